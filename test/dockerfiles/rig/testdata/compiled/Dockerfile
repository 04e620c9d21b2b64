ARG REGISTRY
FROM $REGISTRY/tools AS build
ARG VERSION=1
SHELL ["/bin/bash", "-o", "pipefail", "-c"]
WORKDIR /src
COPY src/ .
RUN mkdir -p /out/bin \
 && tcc -DVERSION=$VERSION -o /out/bin/server server.c \
 && ldd /out/bin/server | grep -o '/[^ ]*' | xargs cp --parents -t /out

FROM scratch
COPY --from=build /out /
USER 65534:65534
ENTRYPOINT ["/bin/server"]
