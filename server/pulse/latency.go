package pulse

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

// fine is how many buckets there are between a duration and its double: a quantile is off by a
// sixteenth at most.
const fine = 8

// buckets reach from 1 µs to more than an hour.
const buckets = 33 * fine

// A Latency counts how long requests took. Any goroutine may use it; its zero value is empty.
type Latency struct{ counts [buckets]atomic.Uint64 }

// Observe counts a request.
func (l *Latency) Observe(took time.Duration) { l.counts[bucketOf(took)].Add(1) }

// ObserveMany is Observe for n requests that took equally long.
func (l *Latency) ObserveMany(took time.Duration, n int) { l.counts[bucketOf(took)].Add(uint64(n)) }

// bucketOf is the place of a duration: the position of its highest bit, then the three behind it.
func bucketOf(took time.Duration) int {
	us := uint64(max(took.Microseconds(), 0))
	if us < fine {
		return int(us)
	}
	shift := bits.Len64(us) - 4
	return min((shift+1)*fine+int(us>>shift)-fine, buckets-1)
}

// lowest is the least duration of a bucket, in µs.
func lowest(bucket int) float64 {
	if bucket < fine {
		return float64(bucket)
	}
	shift := bucket/fine - 1
	return float64(uint64(fine+bucket%fine) << shift)
}

// A Tally is what a Latency has counted for some time.
type Tally [buckets]uint64

// Take gives what was counted since it was last called.
func (l *Latency) Take() *Tally {
	t := new(Tally)
	for i := range l.counts {
		if l.counts[i].Load() > 0 { // most are empty, and to look costs less than to write
			t[i] = l.counts[i].Swap(0)
		}
	}
	return t
}

// add counts more in t, or in a new Tally if t is nil.
func (t *Tally) add(more *Tally) *Tally {
	if t == nil {
		t = new(Tally)
	}
	for i, n := range more {
		t[i] += n
	}
	return t
}

// Quantile is how many ms that share of the requests took at most; nil: there were none.
func (t *Tally) Quantile(share float64) *float64 {
	total := uint64(0)
	for _, n := range t {
		total += n
	}
	if total == 0 {
		return nil
	}
	rank, seen := uint64(math.Ceil(share*float64(total))), uint64(0) // upwards: of a few requests the slowest counts
	for i, n := range t {
		if seen += n; seen >= rank {
			return new((lowest(i) + lowest(i+1)) / 2 / 1000)
		}
	}
	return nil
}
