// NestJS 12 consists of ES modules, which `require()` cannot load while an `import()` is still loading them.
// oxlint-disable import/no-unassigned-import
import '@nestjs/common'
import '@nestjs/microservices'

export * from '../dist/nestjs/nestjs.mjs'
