# The image of a member, on Debian bookworm or trixie; it takes the place of etcd's own. Stages:
# `system` is a small Debian with the libraries, `runtime` is all but the programs, `builder`
# compiles them, the last one puts them in. docker/base-image.sh finds or makes a BASE_IMAGE.
#
#   docker build --build-arg BASE_IMAGE="$(docker/base-image.sh)" -f docker/Dockerfile -t etcdd .
ARG BASE_IMAGE=debian:bookworm-slim

FROM ${BASE_IMAGE} AS system
# The libraries that the programs name, which bring theirs, and etcdctl. Then what a running member
# has no use for goes.
COPY docker/libraries.txt packaging/packages.sh /tmp/
RUN apt-get update -qq \
 && /tmp/packages.sh /tmp/libraries.txt | DEBIAN_FRONTEND=noninteractive xargs \
      apt-get install -y -qq --no-install-recommends \
 && rm /tmp/libraries.txt /tmp/packages.sh \
 && dpkg --purge --force-depends --force-remove-essential --force-remove-protected \
      adduser apt debconf debian-archive-keyring gpgv libapt-pkg6.0 libapt-pkg7.0 login \
      passwd perl-base sqv >/dev/null 2>&1 \
 && rm -rf /usr/lib/*/gconv /var/lib/apt /var/cache/* /var/log/* \
 # gRPC's packages bring other forms of the library, and the compiler of Protobuf.
 && rm -f /usr/lib/*/libgrpc_* /usr/lib/*/libgrpc++_* /usr/lib/*/libgrpcpp_* \
      /usr/lib/*/libprotoc.* \
 && echo 'etcdd:x:2379:2379:etcdd:/var/lib/etcd:/usr/sbin/nologin' >> /etc/passwd \
 && echo 'etcdd:x:2379:' >> /etc/group \
 # Group 0 is that of root without capabilities, and of users that the image does not know.
 && install -d -o 2379 -g 0 -m 770 /var/lib/etcd /var/backups/etcd \
 # Where members of earlier images kept their data.
 && ln -s etcd /var/lib/etcdd \
 && ln -s /usr/bin/etcdctl /usr/local/bin/etcdctl \
 && ln -s etcdd /usr/local/bin/etcd \
 && ln -s etcddutl /usr/local/bin/etcdutl
COPY docker/ready.sh /usr/local/bin/etcdd-ready
COPY docker/start.sh /usr/local/bin/etcdd-start

FROM scratch AS runtime
COPY --from=system / /
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
LABEL org.opencontainers.image.title="etcdd" \
      org.opencontainers.image.description="Key-value store that speaks etcd's API" \
      org.opencontainers.image.licenses="Apache-2.0"
VOLUME /var/lib/etcd
WORKDIR /var/lib/etcd
EXPOSE 2379 2380
HEALTHCHECK --interval=5s --timeout=4s --start-period=30s --retries=3 CMD ["etcdd-ready"]
# No entry point: manifests name the program, as they do with etcd's image.
CMD ["etcdd-start"]

FROM ${BASE_IMAGE} AS builder
WORKDIR /src
COPY packages.txt packaging/packages.sh ./
RUN apt-get update -qq \
 && ./packages.sh packages.txt | DEBIAN_FRONTEND=noninteractive xargs \
      apt-get install -y -qq --no-install-recommends
COPY . .
# How many compilers at a time; each takes up to 1 GiB. Empty: one per processor.
ARG JOBS=
RUN cmake --preset release -DBUILD_TESTING=OFF \
 && cmake --build --preset release --target etcdd etcddutl -j "${JOBS:-$(nproc)}" \
 && strip -o /etcdd build/release/cmd/etcdd/etcdd \
 && strip -o /etcddutl build/release/cmd/etcddutl/etcddutl

FROM runtime
COPY --from=builder /etcdd /etcddutl /usr/local/bin/
