/** The commands `users` and `acl`, the same on Apache's broker and on ours. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Cli } from '../cli.js'

/** Defines the test. `env` has the name server, the TLS settings and an administrator's keys. */
export function itManagesAccess(env: () => NodeJS.ProcessEnv): void {
  it('users and acl let a user send and consume, and take that back', async () => {
    const secrets = [env()['ROCKETMQ_SECRET_KEY']!, 'second-password']
    async function run(line: string, exitCode = 0, input = ''): Promise<string> {
      await using command = new Cli(line.split(' '), env())
      command.stdin.end(input)
      assert.equal(await command.exited(), exitCode, `${line}: ${command.stderr}`)
      for (const secret of secrets) assert.ok(!(command.stdout + command.stderr).includes(secret), line)
      return exitCode === 0 ? command.stdout : command.stderr
    }
    await run('topics create Guarded --queues 1')
    const password = (await run('users create carol --generate-password')).trim()
    secrets.push(password)
    const send = 'send -t Guarded hello --access-key carol --secret-key'
    assert.match(await run(`${send} ${password}`, 1), /action Pub on Topic:Guarded/)
    await run('acl grant carol Topic:Guarded -a pub,sub --from 127.0.0.0/8')
    await run('acl grant carol Group:guarded -a Sub')
    assert.match(await run('acl ls carol'), /^carol +Topic:Guarded +Pub,Sub +Allow +127\.0\.0\.0\/8$/m)
    await run('users update carol --password-stdin', 0, 'second-password\n')
    assert.match(await run(`${send} second-password`), /^SEND_OK/)
    assert.match(
      await run('consume -t Guarded -g guarded --from-first --count 1 --access-key carol --secret-key second-password'),
      / hello\n$/
    )
    assert.match(await run('acl revoke carol Topic:Gaurded', 1), /has no policy for Topic:Gaurded/)
    await run('acl revoke carol Topic:Guarded')
    await run(`${send} second-password`, 1)
    assert.match(await run('users'), /^carol +Normal +yes$/m)
    await run('users delete carol --yes')
    assert.match(await run('users delete carol --yes', 1), /user carol does not exist/)
  })
}
