"""The queries and the tables of `mcs get`.

The rows come from `mcs.query.listings`. The modules `pods`, `claims` and `nodes_and_clusters`
select the rows that a command line requests, and `columns` formats them.
"""
