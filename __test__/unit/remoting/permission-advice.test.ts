import assert from 'node:assert/strict'
import { it } from 'node:test'
import { permissionAdvice } from '../../../ts/remoting/permission-advice.js'

const SEND = 310
const DENIED = 'User:alice has no permission to access Topic:Orders from 10.0.0.7, no matched policies.'

it('advice on a refusal names who signed and what helps', () => {
  assert.match(permissionAdvice('username cannot be null.', undefined, SEND)!, /set the option credentials/)
  assert.match(
    permissionAdvice('check signature failed.', 'alice', SEND)!,
    /"alice": check that credentials\.secretKey/
  )
  assert.match(permissionAdvice('Check signature failed for accessKey=alice', 'alice', SEND)!, /credentials\.secretKey/)
  assert.match(permissionAdvice('User:alice is not found.', 'alice', SEND)!, /mqadmin createUser/)
  assert.match(permissionAdvice('No acl config for alice', 'alice', SEND)!, /mqadmin createUser/)
  assert.match(permissionAdvice('User:alice is disabled.', 'alice', SEND)!, /mqadmin updateUser -s enable/)
  assert.match(permissionAdvice(DENIED, 'alice', SEND)!, /action Pub on Topic:Orders/)
  assert.match(permissionAdvice(DENIED.replace('Topic:Orders', 'Group:g'), 'alice', SEND)!, /action Sub on Group:g/)
  assert.match(permissionAdvice('No default permission for alice', 'alice', SEND)!, /signed with access key "alice"/)
})

it('a refusal that has nothing to do with credentials gets no advice', () => {
  assert.equal(permissionAdvice('the broker[10.0.0.7] sending message is forbidden', 'alice', SEND), undefined)
  assert.equal(permissionAdvice('', undefined, SEND), undefined)
})

it('advice names the action that the refused request needs', () => {
  for (const [action, code] of Object.entries({ Sub: 11, Get: 29, Create: 17, Update: 222, Delete: 215 })) {
    assert.match(permissionAdvice(DENIED, 'alice', code)!, new RegExp(`action ${action} on Topic:Orders`))
  }
})

function advice(resource: string, reason: string, code: number): string {
  return permissionAdvice(`User:alice has no permission to access ${resource} from 10.0.0.7, ${reason}`, 'alice', code)!
}

it('advice names the action that the broker has named', () => {
  assert.match(advice('Topic:Orders', 'no policy allows Delete', 17), /action Delete on Topic:Orders/)
  assert.match(advice('Topic:Orders', 'a policy denies Delete', 17), /action Delete on Topic:Orders/)
  assert.match(advice('Topic:Orders', 'no policy allows Sub or Get', 29), /action Get on Topic:Orders/)
  assert.match(advice('Cluster:main', 'no policy allows Update', 25), /action Update on Cluster:main/)
})
