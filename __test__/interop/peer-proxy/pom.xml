<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Apache's proxy, for the interop tests and the benchmarks. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>rocketmq-native</groupId>
  <artifactId>interop-peer-proxy</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-proxy</artifactId>
      <version>5.5.1</version>
    </dependency>
  </dependencies>
</project>
