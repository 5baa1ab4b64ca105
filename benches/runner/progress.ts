/** Says on standard error what a run is doing. */
export function progress(text: string): void {
  process.stderr.write(`${process.uptime().toFixed(0).padStart(5)} s  ${text}\n`)
}
