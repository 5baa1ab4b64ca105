export * from '../dist/threads/threads.js'
