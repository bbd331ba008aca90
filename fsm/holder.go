package fsm

// HoldersSince is the cluster version from which tokens and files record their holder.
const HoldersSince = 9

func namesHolder(*Proposal) bool { return false }
