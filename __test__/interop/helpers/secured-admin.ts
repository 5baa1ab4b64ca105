/** Runs mqadmin's commands about users, permissions and topics, signed for a user; see SecuredAdmin.java. */
import { javaOutput } from './java-program.js'

/** A user of a broker with ACL. */
export interface User {
  readonly accessKey: string
  readonly secretKey: string
}

/**
 * Runs the commands one after the other in one process.
 *
 * @param commands each as on mqadmin's command line, parts separated by single blanks
 */
export async function mqadmin(user: User, nameServer: string, ...commands: string[]): Promise<void> {
  await javaOutput(`-Drocketmq.namesrv.addr=${nameServer}`, 'SecuredAdmin', user.accessKey, user.secretKey, ...commands)
}
