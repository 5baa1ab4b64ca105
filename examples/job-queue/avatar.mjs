/** Runs in a worker thread. The hash stands in for drawing an image. */
import { pbkdf2Sync } from 'node:crypto'

export default function drawAvatar(job) {
  pbkdf2Sync(job.body, 'avatar', 5_000, 32, 'sha256')
}
