/** An npm registry on loopback: Verdaccio, behind a server that can withhold packages as npm does during its scan. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { Project, manifest } from './project.mjs'

const VERDACCIO = '6.10.4'

export class Registry {
  /** Downloads whose path matches this pattern get 404. */
  withheld
  url
  /** The whole environment of an npm that publishes. It has none of this machine's registries or credentials. */
  publisherEnvironment
  #home = new Project({ dependencies: { verdaccio: VERDACCIO } })
  #server = createServer()

  async start() {
    const { directory } = this.#home
    await this.#home.install({}, ['--omit=dev', '--ignore-scripts'])
    const usualRegistry = (await this.#home.run('npm', ['config', 'get', 'registry'])).trim().replace(/\/$/, '')
    const { runServer } = createRequire(join(directory, 'package.json'))('verdaccio')
    const verdaccio = await runServer({
      self_path: join(directory, 'config.yaml'),
      storage: join(directory, 'storage'),
      uplinks: {},
      packages: { '**': { access: '$all', publish: '$all' } },
      max_body_size: '200mb',
      web: { enable: false },
      log: { type: 'stdout', format: 'json', level: 'fatal' }
    })

    this.#server.on('request', (request, response) => {
      const { method, url } = request
      if (method !== 'GET') return verdaccio.emit('request', request, response)
      // Only the downloads of other people's packages leave loopback.
      if (!url.includes(manifest.name)) return response.writeHead(302, { location: usualRegistry + url }).end()
      if (this.withheld?.test(url)) return response.writeHead(404).end()
      return verdaccio.emit('request', request, response)
    })
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    const address = `//127.0.0.1:${this.#server.address().port}/`
    this.url = `http:${address}`

    this.#home.write('user.npmrc', `registry=${this.url}\n${address}:_authToken=anonymous\nupdate-notifier=false\n`)
    this.publisherEnvironment = {
      PATH: process.env.PATH,
      HOME: directory,
      npm_config_userconfig: join(directory, 'user.npmrc'),
      npm_config_globalconfig: join(directory, 'absent.npmrc')
    }
  }

  async serves(name) {
    const response = await fetch(this.url + name)
    assert.ok([200, 404].includes(response.status), await response.text())
    return response.ok
  }

  stop() {
    this.#server.close()
    this.#server.closeAllConnections()
    this.#home.remove()
  }
}
