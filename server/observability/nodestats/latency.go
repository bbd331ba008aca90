package nodestats

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

// bucketsPerOctave is the number of buckets per power of two, which limits the error of a quantile
// to 1/16.
const bucketsPerOctave = 8

// buckets is the number of buckets, which cover 1 µs to more than an hour.
const buckets = 33 * bucketsPerOctave

// A Latency is a histogram of request durations. It is safe for concurrent use, and its zero value
// is empty.
type Latency struct{ counts [buckets]atomic.Uint64 }

// Observe records one request.
func (l *Latency) Observe(took time.Duration) { l.counts[bucketOf(took)].Add(1) }

// ObserveMany records n requests with the same duration.
func (l *Latency) ObserveMany(took time.Duration, n int) { l.counts[bucketOf(took)].Add(uint64(n)) }

// bucketOf returns the bucket for a duration, based on the position of its highest bit and the next
// three bits.
func bucketOf(took time.Duration) int {
	us := uint64(max(took.Microseconds(), 0))
	if us < bucketsPerOctave {
		return int(us)
	}
	shift := bits.Len64(us) - 4
	return min((shift+1)*bucketsPerOctave+int(us>>shift)-bucketsPerOctave, buckets-1)
}

// lowest returns the lower bound of a bucket in µs.
func lowest(bucket int) float64 {
	if bucket < bucketsPerOctave {
		return float64(bucket)
	}
	shift := bucket/bucketsPerOctave - 1
	return float64(uint64(bucketsPerOctave+bucket%bucketsPerOctave) << shift)
}

// A Tally holds the bucket counts of a Latency for one period.
type Tally [buckets]uint64

// Take returns the counts since the last call and resets them.
func (l *Latency) Take() *Tally {
	t := new(Tally)
	for i := range l.counts {
		if l.counts[i].Load() > 0 { // most buckets are empty, and a load is cheaper than a swap
			t[i] = l.counts[i].Swap(0)
		}
	}
	return t
}

// add adds more to t, or to a new Tally if t is nil, and returns the sum.
func (t *Tally) add(more *Tally) *Tally {
	if t == nil {
		t = new(Tally)
	}
	for i, n := range more {
		t[i] += n
	}
	return t
}

// Quantile returns the duration in ms within which the given fraction of requests completed, or nil
// if there were no requests.
func (t *Tally) Quantile(share float64) *float64 {
	total := uint64(0)
	for _, n := range t {
		total += n
	}
	if total == 0 {
		return nil
	}
	rank, seen := uint64(math.Ceil(share*float64(total))), uint64(0) // round up, so that small samples report the slowest request
	for i, n := range t {
		if seen += n; seen >= rank {
			return new((lowest(i) + lowest(i+1)) / 2 / 1000)
		}
	}
	return nil
}
