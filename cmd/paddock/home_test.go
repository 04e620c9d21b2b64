package main

import (
	"os"
	"os/user"
	"strconv"
	"testing"
)

func TestHomeComesFromTheAccountOnlyIfUnset(t *testing.T) {
	account, err := user.LookupId(strconv.Itoa(os.Getuid()))
	if err != nil {
		t.Skip("this user has no account:", err)
	}
	for given, want := range map[string]string{"": account.HomeDir, "/elsewhere": "/elsewhere"} {
		t.Setenv("HOME", given)
		if ensureHome(); os.Getenv("HOME") != want {
			t.Errorf("HOME=%q became %q, want %q", given, os.Getenv("HOME"), want)
		}
	}
}
