/** Fetches Apache's jars and SDKs and compiles the Java and Go programs, before tests that run at the same time ask for them. */
import { archiveClasses } from './class-archive.js'
import { peerClassPath, proxyClassPath, version4ClassPath } from './java-peer.js'
import { goSdkDriver, javaSdkClassPath, pythonSdkPath } from './sdks.js'

void peerClassPath()
  .then(archiveClasses)
  .then(version4ClassPath)
  .then(proxyClassPath)
  .then(javaSdkClassPath)
  .then(pythonSdkPath)
  .then(goSdkDriver)
