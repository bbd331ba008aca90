package record

// Traits declares how restores treat a record kind. Every kind must set both fields.
type Traits struct {
	Restore RestoreMode
	Access  AccessEffect
}

// A RestoreMode specifies what a restore does with the changes after its point in time.
type RestoreMode uint8

const (
	RestoreRewind       RestoreMode = iota + 1 // undo them
	RestoreReport                              // undo them, and name each record in the plan
	RestoreCarryForward                        // retain them, because they describe the outside world
)

// An AccessEffect specifies how the records of a kind affect access. A restore that keeps
// revocations retains the changes that reduced access, whatever the RestoreMode is.
type AccessEffect uint8

const (
	EffectNone      AccessEffect = iota + 1
	EffectAllows                 // removing or narrowing a record reduces access
	EffectRestricts              // adding or tightening a record reduces access
)
