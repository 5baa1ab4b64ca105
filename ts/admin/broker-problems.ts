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
