"""The target's DNS server, which resolves the open Services of a source for its remote pods.

lookups     Which addresses a name has for a client
records     The DNS records for those addresses
server      Answering a query, or forwarding it to the target's DNS server
transport   Receiving and sending messages over UDP and TCP
"""
