// Package setup tests the set-up scripts with the real apt and dpkg, on a
// temporary root directory and a repository of small packages built by the test.
// It also tests the scripts that run the tests.
package setup
