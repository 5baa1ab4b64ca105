import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { MessageSelector } from '../../../../ts/consumer/subscription/message-selector.js'
import { buildSubscriptionData } from '../../../../ts/consumer/subscription/subscription.js'
import { expressionFor } from '../../../../ts/consumer/subscription/tags.js'
import { InvalidArgumentError } from '../../../../ts/errors.js'

describe('a subscription', () => {
  it('to everything has no tags', () => {
    for (const expression of ['*', ' * ', ['*'], null]) {
      const { subString, tagsSet, codeSet } = buildSubscriptionData('T', expression, 1)
      assert.deepEqual([subString, tagsSet, codeSet], ['*', [], []])
    }
  })

  it('to tags has each of them once, and its hash', () => {
    const { subString, tagsSet, codeSet } = buildSubscriptionData('T', 'TagA || TagB||TagA', 1)
    assert.equal(subString, 'TagA || TagB||TagA')
    assert.deepEqual(tagsSet, ['TagA', 'TagB'])
    assert.deepEqual(codeSet, [2598919, 2598920])
  })

  it('to no tag at all is refused', () => {
    for (const expression of ['||', ' || ', '', []]) {
      assert.throws(() => buildSubscriptionData('T', expression, 1), InvalidArgumentError)
    }
  })

  it('by a selector is the same for tags, and for SQL92 the expression as it is', () => {
    const byTag = MessageSelector.byTag('TagA || TagB')
    assert.deepEqual(buildSubscriptionData('T', byTag, 1), buildSubscriptionData('T', 'TagA || TagB', 1))
    assert.equal(buildSubscriptionData('T', MessageSelector.byTag(null), 1).subString, '*')
    const { subString, expressionType, tagsSet } = buildSubscriptionData('T', MessageSelector.bySql('a > 5'), 1)
    assert.deepEqual([subString, expressionType, tagsSet], ['a > 5', 'SQL92', []])
    assert.throws(() => MessageSelector.bySql(' '), InvalidArgumentError)
  })

  it('to a list, or to tags in quotes, has the expression that brokers and other members know', () => {
    assert.equal(buildSubscriptionData('T', ['b', 'a'], 1).subString, 'a || b')
    assert.equal(buildSubscriptionData('T', 'c || "a,b"', 1).subString, 'a,b || c')
  })

  it('to tags with punctuation that no filter syntax has needs no quotes', () => {
    const tags = [
      'order.created',
      'order-paid',
      'a/b:c@d#1',
      '\u8ba2\u5355',
      'nullable',
      'Outer$Inner',
      'paid(v2)',
      'c++'
    ]
    assert.deepEqual(buildSubscriptionData('T', tags.join('||'), 1).tagsSet, tags)
  })

  it('by the expression for any tags has exactly these', () => {
    const tags = ['"quoted"', 'a b', 'a,b', 'order.*', 'plain', 'undefined']
    assert.deepEqual(buildSubscriptionData('T', expressionFor(tags), 1).tagsSet, tags)
  })
})
