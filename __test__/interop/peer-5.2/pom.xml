<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- The name server and proxy for the broker of peer-5.3. Maven Central has neither in 5.3.0 to 5.3.2. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>rocketmq-native</groupId>
  <artifactId>interop-peer-5.2</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-namesrv</artifactId>
      <version>5.2.0</version>
    </dependency>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-proxy</artifactId>
      <version>5.2.0</version>
    </dependency>
  </dependencies>
</project>
