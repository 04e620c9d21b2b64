package config

import "github.com/paddock-dev/paddock/internal/input"

// OpenGuestsAuto leaves auth.open_guests to the age of the database.
const OpenGuestsAuto = "auto"

// GuestsOpen reports whether auth.open_guests is true. Auto counts as false until
// the master's start has resolved it.
func (a Auth) GuestsOpen() bool {
	open, err := input.Bool(a.OpenGuests)
	return err == nil && open
}
