// Package administration tests random sequences of administration against a model.
//
// A seed selects a sequence of commands, applies, prunes, expirations, offboardings, changes by a delegated
// administrator, SCIM requests, and restores. The sequence runs with the real CLI against one node in virtual
// time. The oracle uses no code of the product. It sends real requests, and checks that:
//
//   - An offboarded user, and every token that the user created, stay denied until auth unblock.
//   - A deactivated user stays denied until SCIM reactivates that subject. The user's API tokens stay denied
//     until the user has also presented a new JWT.
//   - A default restore lifts no restriction: nobody has access that the restored or the latest state denies,
//     unless the plan names the cause. The commands that undo the preserved changes succeed, and give no
//     access that the restored state denies.
//   - Every recorded use that fails after an apply was predicted, or its change was not evaluated.
//   - No sequence of a delegate's changes lets a blocked request reach the server.
//   - A restricted tool with a new name or a renamed argument runs only after an administrator's approval.
//   - Unknown groups and an unverified address never allow a call that is denied if they are known.
//   - A restriction that denies a delegate's call also denies it to every token that the delegate creates, and to
//     every token for the delegate.
//   - Provisioning a user, with or without scim.groups, lifts no restriction. A restriction on a group also
//     applies to a member whom only the directory lists, and to a member's JWT without a groups claim.
//   - A token for a person makes no call and no admin request that the person's newest JWT cannot make.
//   - After each kind of sign-in, a person's token stops when the provider ends the person, and loses the groups
//     that the person loses, also across a restore. A token whose user nobody can confirm is named by status, and
//     stops after seven days.
//   - A role's condition that excludes a user also excludes the user's JWT without a groups claim.
//   - An adoption never admits the token of a user who has left.
//   - A change followed by its revert leaves an equal export. A rejected revert changes nothing.
//
// By default, the test runs a fixed range of seeds, and with -short a part of it. Two variables select
// other seeds:
//
//	ADMIN_SEQUENCES=5000 go test -v -timeout 1h ./test/administration  # also prints counts
//	ADMIN_SEED=1234 go test -v ./test/administration                   # prints one sequence
//
// If both are set, the range starts at ADMIN_SEED. A new document kind or field fails
// TestEveryFieldIsGenerated until values_test.go has values or an exemption for it.
package administration
