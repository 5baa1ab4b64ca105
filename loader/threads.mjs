export * from '../dist/threads/threads.mjs'
