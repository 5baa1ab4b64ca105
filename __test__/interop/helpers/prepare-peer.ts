/** Fetches Apache's jars and SDKs and compiles the Java and Go programs, before tests that run at the same time ask for them. */
import { peerClassPath, serverClassPath } from './java-peer.js'
import { goSdkDriver, javaSdkClassPath, pythonSdkPath } from './sdks.js'

void peerClassPath()
  .then(() => serverClassPath('peer-4'))
  .then(() => serverClassPath('peer-proxy'))
  .then(javaSdkClassPath)
  .then(pythonSdkPath)
  .then(goSdkDriver)
