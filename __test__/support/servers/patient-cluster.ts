/** Settings with which a loaded machine causes no failovers of its own. */
export const PATIENT_CLUSTER = { controllerHeartBeatTimeoutMills: 10_000, haMaxTimeSlaveNotCatchup: 10_000 }
