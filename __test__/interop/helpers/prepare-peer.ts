/**
 * Fetches Apache's jars and SDKs and compiles the Java and Go programs, before tests that run at the same time ask
 * for them. It runs while the addon is built, so nothing that it imports may load the addon.
 */
import { peerClassPath, proxyClassPath, version4ClassPath } from './java-peer.js'
import { goSdkDriver, javaSdkClassPath, pythonSdkPath } from './sdks.js'

void peerClassPath()
  .then(version4ClassPath)
  .then(proxyClassPath)
  .then(javaSdkClassPath)
  .then(pythonSdkPath)
  .then(goSdkDriver)
