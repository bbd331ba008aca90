// Package aws verifies signed requests with botocore. make aws-proof runs it.
package aws
