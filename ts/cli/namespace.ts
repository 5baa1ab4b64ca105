/** `--namespace`, for every command that names a topic or a group of a cluster. */
import { Argument, type Command, Option } from 'commander'
import { quoted } from '../errors.js'
import { noEffect } from './ignored-words.js'

const NAMES_RESOURCE = /<(?:topic|group)>$/

/** An argument that names a topic or a group, although its placeholder does not say so. */
export class ResourceArgument extends Argument {}

/**
 * Adds the flag to this command and its subcommands, wherever the placeholder of a flag or argument is a topic or a
 * group. The commands get the full names, as `Admin` needs them.
 */
export function addNamespaceFlag(command: Command): void {
  command.commands.forEach(addNamespaceFlag)
  const connects = command.options.some(({ long }) => long === '--name-server')
  const options = command.options.filter(({ flags }) => NAMES_RESOURCE.test(flags))
  if (!connects || (options.length === 0 && !command.registeredArguments.some(isResource))) return
  command
    .addOption(new Option('--namespace <name>', 'namespace of the named topics and groups').env('ROCKETMQ_NAMESPACE'))
    .hook('preAction', () => applyNamespace(command, options))
  if (command.registeredArguments.some(isResource)) return
  const namesNone = (): boolean => options.every(option => command.getOptionValue(option.attributeName()) === undefined)
  noEffect(command, ['--namespace'], `without ${options.map(({ long }) => long).join(' or ')}`, namesNone)
}

function isResource(argument: Argument): boolean {
  return argument instanceof ResourceArgument || NAMES_RESOURCE.test(`<${argument.name()}>`)
}

async function applyNamespace(command: Command, options: readonly Option[]): Promise<void> {
  const { namespace } = command.opts<{ namespace?: string }>()
  if (namespace === undefined || namespace === '') return
  const { NAMESPACE_RULE, isNamespace, wrapNamespace } = await import('../client/namespace.js')
  if (!isNamespace(namespace)) {
    throw new Error(`--namespace (or ROCKETMQ_NAMESPACE) ${NAMESPACE_RULE}, not ${quoted(namespace)}`)
  }
  // An empty name stays empty, so that the command still refuses it.
  const wrapped = (name: unknown): unknown =>
    typeof name === 'string' && name !== '' ? wrapNamespace(namespace, name) : name
  for (const option of options) {
    const key = option.attributeName()
    const name: unknown = command.getOptionValue(key)
    if (name !== undefined) command.setOptionValue(key, wrapped(name))
  }
  for (const [index, argument] of command.registeredArguments.entries()) {
    if (isResource(argument)) command.processedArgs[index] = wrapped(command.processedArgs[index])
  }
}
