<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Apache's broker 5.3.1, for the interop tests. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>rocketmq-native</groupId>
  <artifactId>interop-peer-5.3</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-broker</artifactId>
      <version>5.3.1</version>
    </dependency>
  </dependencies>
</project>
