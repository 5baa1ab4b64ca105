/** What this package's broker reports as wrong in its runtime information. Apache's has no such fields. */
export function brokerProblems(runtime: Readonly<Record<string, string>>): { stalled?: string; dropped?: string } {
  const { stalledServices = '', droppedMessages = '0', lastDropReason } = runtime
  return {
    ...(stalledServices !== '' && { stalled: `has stalled background tasks: ${stalledServices}` }),
    ...(Number(droppedMessages) > 0 && {
      dropped: `has dropped ${droppedMessages} of its waiting messages since it started; last cause: ${lastDropReason}`
    })
  }
}

/** Whether runtime information comes from this package's broker. Its version reads like Apache's. */
export function isNativeBroker(runtime: Readonly<Record<string, string>>): boolean {
  return 'droppedMessages' in runtime
}
