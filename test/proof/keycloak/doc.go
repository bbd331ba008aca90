// Package keycloak follows the identity provider guide with Keycloak's own distribution. make keycloak-proof runs it.
package keycloak
