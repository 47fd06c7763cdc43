"""The controllers that let a claim follow its first pod (see design decision 0068).

In a target, `guest_creator` prepares the guest claims of a delegate, `guest_states` marks them as
used or abandoned, and `guest_responder` resizes and deletes them for their source. In a source,
`claim_responder` holds and releases claims, `placeholders` binds and updates them, and `reclaimer`
deletes their data.
"""
