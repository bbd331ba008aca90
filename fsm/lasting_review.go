package fsm

// LastingReviewsSince is the cluster version from which a review outlasts changes to its upstream.
const LastingReviewsSince = 9

func hasLastingReview(*Proposal) bool { return false }
