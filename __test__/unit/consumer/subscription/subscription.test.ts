import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { MessageSelector } from '../../../../ts/consumer/subscription/message-selector.js'
import { buildSubscriptionData, warningAbout } from '../../../../ts/consumer/subscription/subscription.js'
import { InvalidArgumentError } from '../../../../ts/errors.js'

function doubt(expression: string): string | undefined {
  return warningAbout(buildSubscriptionData('T', expression, 1))
}

describe('a subscription', () => {
  it('to everything has no tags', () => {
    for (const expression of ['*', '', ' * ', null]) {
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
    // The list is what a program in JavaScript may hand over.
    for (const expression of ['||', ' || ', ['A', 'B'] as unknown as string]) {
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

  it('to what is hardly a tag is doubted, and told what it is taken for', () => {
    const usual = ['*', 'TagA || TagB', 'a', 'order.created||order-paid', 'a/b:c@d#1', '\u8ba2\u5355', 'nullable']
    for (const expression of usual) assert.equal(doubt(expression), undefined)
    const unusual = [
      "Tag = 'a'",
      'a,b',
      'a;b',
      'a|b',
      'a b',
      '${tag}',
      'a && b',
      'order.*',
      '!a',
      '* || a',
      'undefined'
    ]
    for (const expression of unusual)
      assert.match(doubt(expression) ?? '', /^the expression .* for topic T only matches/)
    assert.match(
      doubt('a || b,c')!,
      /^the expression "a \|\| b,c" .* whose tag is exactly "a" or "b,c"; tags are written/
    )
  })
})
