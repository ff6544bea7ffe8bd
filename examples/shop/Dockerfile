FROM node:26-slim
ENV NODE_ENV=production
WORKDIR /app
COPY . ./
RUN npm ci --omit=dev
USER node
# Cloud Run sets K_SERVICE to orders, billing or shipping. With `exec`, SIGTERM reaches the service.
CMD exec node "$K_SERVICE.mjs"
