// Stands in for wildcard DNS: every name under E2B_DOMAIN leads to loopback.
import dns from 'node:dns'

const lookup = dns.lookup
dns.lookup = (host, ...rest) => lookup(host.endsWith(`.${process.env.E2B_DOMAIN}`) ? '127.0.0.1' : host, ...rest)
