export * from '../dist/nestjs/nestjs.js'
