package fault

// NetworkRulesLost has the ret_code of a full host, on which the master tries another.
var NetworkRulesLost = code("network_rules_lost", ClassUnavailable, 130480, "the host's nftables rules for sandboxes were removed or changed and have not been restored yet", "retry; if it persists, check the cubelet's log for the nft error")
