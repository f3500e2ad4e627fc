# Compose has no conditions. The Redis containers extend one of these, so that they do not start if REDIS_CONNECTION is set.
services:
  redis: {scale: 1}
  redis-elsewhere: {scale: 0}
