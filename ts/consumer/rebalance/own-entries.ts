/**
 * One list of members for each entry of this client, in which that entry is its first.
 *
 * Apache's broker lists members by connection, and keeps one that was dropped silently for two minutes. The other
 * members leave a share to each entry, but a strategy finds only the first with an id, so nobody would read the other
 * share.
 */
export function listsOfOwnEntries(members: readonly string[], clientId: string): (readonly string[])[] {
  const lists = [members]
  const last = members.lastIndexOf(clientId)
  // The list is sorted, so the entries are adjacent.
  for (let at = members.indexOf(clientId); at < last; at++) lists.push(lists.at(-1)!.with(at, `${clientId}#${at}`))
  return lists
}
