package fault

// NetworkRulesLost has the ret_code of a full host, on which the master tries another.
var NetworkRulesLost = code("network_rules_lost", Unavailable, 130480, "the host's nftables rules for sandboxes were removed or changed and are not restored yet", "try again; if it persists, the cubelet's log says why nft fails")
