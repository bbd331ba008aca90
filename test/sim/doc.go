// Package sim has tests only: whole clusters in virtual time. Three or five
// unmodified nodes (raft and its transport, TLS, Pebble, leader tasks) run in one
// testing/synctest bubble, over a network and disks in memory, while clients
// work on all of them and a nemesis takes them apart.
//
// A seed decides the size of the cluster, its settings, the clients and every
// fault. It does not decide how goroutines interleave: the same seed repeats the
// same faults at the same times, and a failure with high probability. Each seed
// runs in a process of its own, because Pebble's pools do not survive a second
// bubble.
//
//	make sim-short                                      24 seeds, as CI does
//	make sim-full                                       200 seeds, as make check-all does
//	make sim                                            2,000 seeds
//	SIM_SEED=17 go test ./test/sim -run TestSeed -v     one of them, with its trace
//	SIM_FIRST=5000 SIM_SEEDS=100 go test ./test/sim     others
//	make power-loss                                     every node loses its power at once, more than 500 times
//
// # Why a seed is not repeated to the bit
//
// The Go runtime can be made to schedule in the same way again, by an overlay over
// five of its files (the choice of select, timers of one instant, seeds of maps and
// hashes, preemption). In a trial with hashicorp/raft and Pebble alone every run of a
// seed was the same then, on one processor and without garbage collection; with the
// collector 85 of 100 were, on two processors none. Here whole nodes run on one or two
// on purpose, with the collector, and draw keys for TLS; and the patch would have to
// follow each Go release. So a failing seed prints its trace and is run until it fails
// again.
//
// # What is checked
//
//   - Registry entries and sessions are linearizable, per key, by the models of
//     test/model; a history that cannot be decided fails, too. A request that was answered with an error that promises that
//     nothing was applied must not have been.
//   - Every view on any node, in whatever mode: it is as fresh as it says, holds
//     every write that its index says, and equals every other view of that index.
//   - Nothing is applied twice: no value is seen at two revisions, no revision is
//     given twice, and counters that clients raise by compare-and-set add up.
//   - Revisions, indexes and log times grow together; log time keeps to the clocks
//     of the nodes, and no session expires within its TTL.
//   - After all clocks are set back, and set forward again, the dates of changes follow them.
//   - After the faults: every node is a voter again, ready within a minute, at the
//     same index with the same digest; its disk, opened again after a power
//     failure, holds that state and scrubs clean.
//   - With up to a second per fsync on each node, a majority replaces a crashed leader. A pause of all
//     disks stops no node, even after slow writes. A leader whose disk alone hangs is replaced
//     within ten seconds.
//   - No node stops by itself, finds its state wrong, or refuses to start; nothing
//     that a node has started outlives it.
package sim
