<!-- No logs in tests: Apache's own configuration takes a fifth of a server's start, for files that nobody reads. -->
<configuration>
  <root level="OFF"/>
</configuration>
