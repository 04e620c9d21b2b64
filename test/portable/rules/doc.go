// Package rules tests when saved state is durable and where it can be used, with real hosts.
package rules
