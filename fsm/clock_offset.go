package fsm

// ClockOffsetSince is the cluster version from which the offset between log time and dates is stored.
const ClockOffsetSince = 9

func recordsClockOffset(*Proposal) bool { return false }
