package fsm

// ConfirmationsSince is the cluster version from which groups grant only while they are confirmed.
const ConfirmationsSince = 9

func confirmsGroups(*Proposal) bool { return false }
