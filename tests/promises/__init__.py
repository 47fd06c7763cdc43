"""What released versions offered to users and their programs: each later version offers it, too.

    COMMIT.json               what that commit offered (``offers``)
    program_of_5ecdc32.py     a program as a user could have written it then

At a release: ``python -m tests.promises.offers > tests/promises/COMMIT.json``.
"""
