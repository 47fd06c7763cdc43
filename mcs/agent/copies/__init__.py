"""ConfigMaps and Secrets follow a pod into the cluster where it runs.

The target asks for what its delegates use (``copy_controller``), and the source answers
(``originals``), by confidential requests (``mcs.agent.sealed.requests``). Nothing of their
content is in the log, in a log line or in an error (I10).

Services go where the pods run that they select (``shared_services``), in the same way.
"""
