// Package clitest provides fixtures for tests of mcpraft commands. Start with NewApp.
package clitest
