# Base images for an engine that reaches no registry. base-images.ts puts beside this file what it copies.
# The stand-in for DynamoDB is dynoxide, with one shard and no conflicts, throttling or reordering. Postgres (15, not
# 16) and NATS are Debian's builds.
FROM scratch AS debian
ADD rootfs.tar /
CMD ["bash"]

FROM debian AS node
COPY --chmod=755 install.sh /
RUN /install.sh libatomic1
RUN groupadd --gid 1000 node && useradd --uid 1000 --gid node --create-home --shell /bin/bash node
COPY node /usr/local/bin/node
COPY npm /usr/local/lib/node_modules/npm
# npm's traffic may be checked against a private authority.
COPY ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
RUN ln -s ../lib/node_modules/npm/bin/npm-cli.js /usr/local/bin/npm && ln -s ../lib/node_modules/npm/bin/npx-cli.js /usr/local/bin/npx
ENV NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt
CMD ["node"]

FROM debian AS tools
COPY --chmod=755 install.sh /
RUN /install.sh busybox curl sqlite3

FROM tools AS nats
# The official image has the wget of BusyBox, whose options differ from those of GNU.
RUN ln -s /bin/busybox /usr/local/bin/wget
COPY nats-server /usr/local/bin/nats-server
CMD ["nats-server"]

FROM tools AS dynamodb
RUN useradd dynamodblocal
COPY dynoxide /usr/local/bin/dynoxide
COPY --chmod=755 dynamodb.sh /usr/local/bin/java
USER dynamodblocal
WORKDIR /tmp
ENTRYPOINT ["java"]

FROM tools AS postgres
# Without its compiler for queries, which is most of it.
RUN /install.sh postgresql && rm -rf /usr/lib/llvm* /usr/lib/*/libLLVM*
COPY --chmod=755 postgres.sh /usr/local/bin/docker-entrypoint.sh
# The official image's number, by which Kubernetes names the user.
RUN usermod --uid 999 postgres && groupmod --gid 999 postgres && ln -s /usr/lib/postgresql/*/bin/* /usr/local/bin/
ENV PGDATA=/var/lib/postgresql/data
VOLUME /var/lib/postgresql/data
STOPSIGNAL SIGINT
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["postgres"]
