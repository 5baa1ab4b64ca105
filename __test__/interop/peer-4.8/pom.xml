<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Apache RocketMQ 4.8.0, for the interop tests. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>rocketmq-native</groupId>
  <artifactId>interop-peer-4.8</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-namesrv</artifactId>
      <version>4.8.0</version>
    </dependency>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-broker</artifactId>
      <version>4.8.0</version>
    </dependency>
  </dependencies>
</project>
