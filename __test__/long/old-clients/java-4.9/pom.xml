<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- The client and mqadmin of Apache RocketMQ 4.9, for the long tests. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>rocketmq-native</groupId>
  <artifactId>java-4.9</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-tools</artifactId>
      <version>4.9.7</version>
    </dependency>
  </dependencies>
</project>
