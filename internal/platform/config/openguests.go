package config

import "github.com/paddock-dev/paddock/internal/platform/input"

// OpenGuestsAuto is the default of auth.open_guests, and means false.
const OpenGuestsAuto = "auto"

// GuestsAuto reports whether auth.open_guests is auto or empty.
func (a Auth) GuestsAuto() bool { return a.OpenGuests == OpenGuestsAuto || a.OpenGuests == "" }

// GuestsOpen reports whether auth.open_guests is true.
func (a Auth) GuestsOpen() bool {
	open, err := input.Bool(a.OpenGuests)
	return err == nil && open
}
