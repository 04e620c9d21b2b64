ARG REGISTRY
FROM $REGISTRY/tools AS build
ARG MIRROR
WORKDIR /app
COPY package*.json ./
RUN npm install --registry "$MIRROR/npm" --no-audit --no-fund --no-update-notifier
COPY . .
RUN npm run build --no-update-notifier

FROM $REGISTRY/busybox
ENV NODE_ENV=production
COPY --from=build --chown=1000:1000 /app /app
WORKDIR /app
CMD sleep 86400
