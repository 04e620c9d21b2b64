# Builds Paddock from this clone, for compose.yaml. See docs/guides/container.md.
FROM golang:1.27 AS go

FROM node:26-trixie-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates git
COPY --from=go /usr/local/go /usr/local/go
ENV PATH=/usr/local/go/bin:$PATH
WORKDIR /src
COPY . .
# install.sh would continue without the console if its packages could not be installed.
RUN --mount=type=cache,target=/root/go/pkg --mount=type=cache,target=/root/.cache/go-build --mount=type=cache,target=/root/.npm \
    scripts/console.sh modules && DESTDIR=/out scripts/install.sh

FROM debian:13-slim
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates e2fsprogs iproute2 kmod nftables && rm -rf /var/lib/apt/lists/*
COPY --from=build /out/ /
ENTRYPOINT ["/usr/bin/paddock"]
CMD ["up", "--container"]
