-- The makers of webhooks, and the tenants' budgets for events.

-- +goose Up
CREATE TABLE IF NOT EXISTS event_budget (
	tenant_id TEXT NOT NULL,
	purpose TEXT NOT NULL,
	full_us INTEGER NOT NULL,
	omitted INTEGER NOT NULL,
	PRIMARY KEY (tenant_id, purpose)
) STRICT;

ALTER TABLE webhook ADD COLUMN maker_key TEXT NOT NULL DEFAULT '';
ALTER TABLE webhook ADD COLUMN maker_tenant TEXT NOT NULL DEFAULT '';
ALTER TABLE webhook ADD COLUMN maker_user BLOB NOT NULL DEFAULT x'';
ALTER TABLE webhook ADD COLUMN maker_name BLOB NOT NULL DEFAULT x'';
