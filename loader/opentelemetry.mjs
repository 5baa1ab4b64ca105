export * from '../dist/telemetry/opentelemetry.mjs'
