# A name server and a broker with no JVM:
#
#   docker build -f docker/Dockerfile -t rocketmq-native .
#   docker run -p 9876:9876 -p 10911:10911 -p 10909:10909 -p 8081:8081 -v rocketmq:/data rocketmq-native
#
# It requires TLS and a user. The first start creates both in /data/security, and the log says how to connect.
#
# Clients get the broker's address from the name server. ADVERTISE is the host name in that address, so pass
# -e ADVERTISE=mq.example for clients on other machines. Published ports must equal the container's ports,
# except 8081: gRPC clients (Apache's 5.x SDKs) may reach that by any host and port.
FROM rust:1.100-slim-trixie AS rust

FROM node:26-trixie AS build
COPY --from=rust /usr/local/rustup /usr/local/rustup
COPY --from=rust /usr/local/cargo /usr/local/cargo
ENV RUSTUP_HOME=/usr/local/rustup CARGO_HOME=/usr/local/cargo PATH=/usr/local/cargo/bin:$PATH
WORKDIR /source
COPY . .
RUN npm ci && npm pack --pack-destination /tmp
RUN npm install --global --prefix /opt/rocketmq-native --ignore-scripts --legacy-peer-deps /tmp/rocketmq-native-*.tgz
# Backups to S3 and their encryption need these optional packages. The image gets the versions that were tested.
RUN npm install --global --prefix /opt/rocketmq-native --ignore-scripts \
  $(npm ls --parseable --long --depth 0 @aws-sdk/client-s3 age-encryption | cut -d : -f 2)

FROM node:26-trixie-slim
COPY --from=build /opt/rocketmq-native /opt/rocketmq-native
ENV PATH=/opt/rocketmq-native/bin:$PATH ADVERTISE=127.0.0.1
RUN install -d -o node -g node /data /secrets
# The user `node`, as a number so that Kubernetes can verify runAsNonRoot.
USER 1000
WORKDIR /data
VOLUME /data
EXPOSE 9876 10911 10909 8081
HEALTHCHECK --interval=10s --timeout=3s --start-period=5m \
  CMD ["node", "-e", "require('node:net').connect(10911, '127.0.0.1', () => process.exit(0)).on('error', () => process.exit(1))"]
# A new volume is secured, and stays so. One with the data of an open broker is refused, because its clients have no
# passwords yet: for that one, set SECURITY to --secure or --allow-unsecured.
# `exec` makes the broker the process that gets SIGTERM: it completes the requests in flight and flushes.
CMD ["sh", "-c", "[ -e /data/commitlog ] || : ${SECURITY:=--secure}; exec rocketmq-native broker $SECURITY --grpc-port 8081 --host 0.0.0.0 --advertise \"$ADVERTISE\" --data /data"]
