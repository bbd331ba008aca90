// Package policy tests roles, rate limits, guardrails and approvals against a model.
//
// A seed selects a plan from tables: rules, a route, the behavior and deployment of an upstream, a second
// user, a dishonest retry, a change by a delegated administrator, and up to three events during the call,
// such as a restore. The plan runs against three real servers in virtual time. The clients, the upstream
// and the administrator record their observations in a history. The oracle, which uses no code of the
// product, then checks that:
//
//   - A result, request state or task reaches only its user. Each instance numbers its tasks from 1.
//   - A process that a client runs receives only that client's requests, and is initialized once. Its results,
//     annotations and approvals apply to no other process, even of the same user. It survives its node.
//   - Every later request of a call reaches the instance that received the first request.
//   - An approval covers the arguments with which the tool acts, also after a replayed or altered state.
//   - A tool starts at most once, and never without permission or a required approval.
//   - A call whose error is retryable has not started, even if a proxy has replaced the server's response.
//   - A task ends when its user loses the role, also after the loss of its node.
//   - A call through mcpraft stdio, which is the real package bridge, fails at once at a disabled upstream.
//   - A canceled call that has not been sent never starts, and stops waiting for a slow webhook.
//   - Under the action once, no retry starts the tool again, and a repeat gets the first result.
//   - The tool receives the fixed argument that is in force, even if a webhook changes it.
//   - Planted content never crosses a guardrail that applies.
//   - An allowed, undisturbed call completes, is counted once, and has one completion event.
//     A planned change, such as a larger pool, a reload or a rolling restart, is no disturbance.
//   - A call that waits for a rate limit obeys the same rules, and starts only at its turn.
//   - A failed call has a cause in the audit log, and the history explains that cause.
//   - The request ID in any error that a client receives leads to a cause and a next step.
//   - Usage history equals the upstream's count, also across tasks, approvals and a rolling restart.
//   - Polled and pushed events obey the same rules, and a stream ends with its user's role. A webhook
//     subscription reaches only an upstream that allows it.
//   - The token for an ID-JAG gets the same decisions as a JWT. Unknown groups match every guardrail of a
//     group, and no grant.
//   - Two users never share an exchanged token. exchange_test.go checks that with separate sequences.
//   - A token for a person allows what both its roles and the person allow. personal_token_test.go checks that
//     with a separate sequence.
//   - Each part of a grant ends at its own time, and a selection in the URL only narrows. grant_parts_test.go and
//     selection_test.go check that with separate sequences.
//   - A renamed tool escapes no restriction, at any node or endpoint. rename_test.go has separate sequences.
//   - Equivalent calls get the same decision. Seeds 2n and 2n+1 differ only in their route.
//
// By default, the test runs a fixed range of seeds, and with -short a part of it. Two variables select
// other seeds:
//
//	POLICY_HISTORIES=20000 go test -v -timeout 1h ./test/policy  # also prints counts per dimension
//	POLICY_SEED=1234 go test -v ./test/policy                    # prints one pair of histories
//
// If both are set, the range starts at POLICY_SEED. POLICY_ONLY limits a range to the pairs with certain
// choices, such as "upstream: stdio; pool enlarged".
//
// A seed determines the plan but not the order of goroutines, so a race can take several runs to
// reproduce. If the test hangs, look for a retry without a delay, or a mutex that the product holds during
// I/O: virtual time stops while a goroutine runs or waits for a mutex.
//
// To add a value or an event, add a row to its table. To add a dimension, add a table, a field of
// plan and a line to generate; each seed retains its other choices. A new transport, session mode,
// guardrail action or upstream field fails completeness_test.go until it is generated or exempt.
package policy
