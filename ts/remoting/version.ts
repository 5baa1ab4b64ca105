/** Ordinal of V5_0_0_SNAPSHOT (`common/MQVersion.java`). */
const FIRST_5X = 412

/** Whether the version in a response header is that of a server before 5.0. Apache's proxy, which is newer, sends 0. */
export function isBefore5(version: number): boolean {
  return version > 0 && version < FIRST_5X
}
