/** Compiled, never run: the types of `apply()`'s results. */
import type { Admin, AnyKind, AppliedChange, ApplyOptions, Declaration } from '../../../ts/index.js'

/** A parsed file has the type `any`, and fits programs from before and after `settings` could be declared. */
export async function parsed(admin: Admin, text: string, entries: ApplyOptions, all: ApplyOptions<AnyKind>) {
  const changes = await admin.apply(JSON.parse(text))
  const ofEntries: AppliedChange[] = changes
  const ofAll: AppliedChange<AnyKind>[] = await admin.apply(JSON.parse(text), all)
  await admin.apply(JSON.parse(text), entries)
  return [ofEntries, ofAll, changes.filter(({ kind }) => kind === 'setting')]
}

/** A typed declaration keeps its exact result, and its check of names. */
export async function typed(admin: Admin, declaration: Declaration) {
  // @ts-expect-error a change of a setting is not a change of an entry
  const ofSettings: AppliedChange[] = await admin.apply({ settings: { fileReservedTime: 1 } })
  // @ts-expect-error there is no such section
  await admin.apply({ topic: {} })
  // @ts-expect-error no setting is declared
  return [ofSettings, (await admin.apply(declaration)).filter(({ kind }) => kind === 'setting')]
}
