import { InvalidArgumentError } from '../../errors.js'

/**
 * Filters the messages of a subscription (`client/consumer/MessageSelector.java`).
 *
 * ```ts
 * consumer.subscribe('Orders', MessageSelector.bySql("region = 'north' AND amount BETWEEN 10 AND 99"))
 * ```
 */
export class MessageSelector {
  /** `TAG` or `SQL92`. */
  readonly expressionType: 'TAG' | 'SQL92'
  /** The tags or the SQL92 expression. */
  readonly expression: string | null

  private constructor(expressionType: 'TAG' | 'SQL92', expression: string | null) {
    this.expressionType = expressionType
    this.expression = expression
  }

  /**
   * Selects messages by an SQL92 expression over their properties. The broker evaluates it, and needs
   * `enablePropertyFilter=true`. It supports property names, `'strings'`, numbers, `TRUE`, `FALSE`; `=`, `<>`, `>`,
   * `>=`, `<`, `<=`, `BETWEEN`, `IN`, `IS NULL`, `CONTAINS`, `STARTSWITH`, `ENDSWITH`; `NOT`, `AND`, `OR`.
   *
   * @throws InvalidArgumentError if the expression is empty. The broker checks its syntax
   */
  static bySql(sql: string): MessageSelector {
    if (typeof sql !== 'string' || sql.trim() === '') {
      throw new InvalidArgumentError("an SQL92 expression must be a string such as 'a > 5'")
    }
    return new MessageSelector('SQL92', sql)
  }

  /**
   * Selects messages with one of these tags, as in `A || B`; `*` or null selects all. Equivalent to passing the
   * string.
   */
  static byTag(tag: string | null): MessageSelector {
    return new MessageSelector('TAG', tag)
  }
}
