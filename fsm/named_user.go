package fsm

// NamedUsersSince is the cluster version from which grants add to the tokens of named users.
const NamedUsersSince = 9

func grantsToNamedUser(*Proposal) bool { return false }
