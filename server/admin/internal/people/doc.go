// Package people serves the admin operations on users, their sign-ins, offboarding and usage. Start
// with [Handlers.Routes].
package people
