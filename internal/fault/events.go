package fault

// The codes of events and webhooks.
var (
	EventCursorExpired  = code("event_cursor_expired", ClassConflict, 0, "the cursor is older than the retained events, or the database was restored since", "list events without a cursor to get a new one, and then read the current state of your objects")
	WebhookNotFound     = code("webhook_not_found", ClassNotFound, 0, "the tenant has no webhook with that ID", "check the ID with `paddock webhook list`")
	WebhookLimitReached = code("webhook_limit_reached", ClassConflict, 0, "the tenant has the maximum number of webhooks", "delete one with `paddock webhook delete`")
)
