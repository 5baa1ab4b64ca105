/** For nodes in processes of their own, where one that is starved looks frozen. `startCluster()` does not need it. */
export const PATIENT_CLUSTER = { controllerHeartBeatTimeoutMills: 10_000, haMaxTimeSlaveNotCatchup: 10_000 }
