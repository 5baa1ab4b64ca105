import { MessageStore } from '../../store/message-store.js'
import { RecoveryDisplay } from '../recovery-display.js'
import type { Terminal } from '../terminal.js'

/** Opens a store read-only, and shows the progress of a long recovery. */
export async function openToRead(terminal: Terminal, directory: string): Promise<MessageStore> {
  const recovery = new RecoveryDisplay(terminal.stderr)
  return MessageStore.open({ directory, readOnly: true, onRecovery: recovery.update }).finally(() => recovery.end())
}
