<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!--
    The real Apache RocketMQ, as a peer for the interop tests and the benchmark:
    mvn dependency:copy-dependencies -DoutputDirectory=DIR
  -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>rocketmq-native</groupId>
  <artifactId>interop-peer</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <properties>
    <rocketmq>5.5.1</rocketmq>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-namesrv</artifactId>
      <version>${rocketmq}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-broker</artifactId>
      <version>${rocketmq}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-tools</artifactId>
      <version>${rocketmq}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-client</artifactId>
      <version>${rocketmq}</version>
    </dependency>
  </dependencies>
</project>
