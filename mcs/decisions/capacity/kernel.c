/* Counts how many pods of one shape fit on nodes. kernel.py has the same logic in numpy. */
#include <stdint.h>

#define BITS 20
#define MAX_REPLICAS ((int64_t)1 << 40)

/* The arrays of KernelTable in kernel.py, in the same order, followed by the numbers of resources,
 * nodes, clusters and requested resources. */
typedef struct {
    const int64_t *changes, *previous, *before, *free, *rank, *place, *ranges, *resources, *amounts;
    const uint8_t *passes;
    int64_t *rooms;
    int64_t resource_count, nodes, clusters, request_count;
} KernelTable;

/* Return how many pods fit into the free amounts, which are `step` elements apart. The index of the
 * limiting resource is stored in `limit`. */
static int64_t count_fitting(const KernelTable *t, const int64_t *free, int64_t step,
                             int64_t *limit)
{
    /* The first resource is the number of pod slots. */
    int64_t replicas = free[0];
    *limit = 0;
    for (int64_t r = 1; r < t->request_count; r++) {
        int64_t left = free[t->resources[r] * step], amount = t->amounts[r];
        /* Comparing the product first avoids most divisions. */
        if (left < (__int128)replicas * amount) {
            /* Round down for negative amounts too, as numpy does. */
            replicas = left / amount - (left % amount < 0);
            *limit = r;
        }
    }
    return replicas < MAX_REPLICAS ? replicas : MAX_REPLICAS;
}

/* Update the replicas of each cluster for the changes from index `begin` to `end`. */
void follow(const KernelTable *t, int64_t begin, int64_t end)
{
    int64_t limit;
    for (int64_t i = begin; i < end; i++) {
        int64_t row = t->changes[i];
        if (t->previous[i] >= begin || !t->passes[row])
            continue;
        int64_t before = count_fitting(t, t->before + i * t->resource_count, 1, &limit);
        int64_t after = count_fitting(t, t->free + row, t->nodes, &limit);
        t->rooms[t->place[row]] += (after > 0 ? after : 0) - (before > 0 ? before : 0);
    }
}

/* Write the keys of the rows from `begin` to `end` into `found`. */
void keys(const KernelTable *t, int64_t begin, int64_t end, int64_t *found)
{
    for (int64_t row = begin; row < end; row++) {
        int64_t limit, replicas = count_fitting(t, t->free + row, t->nodes, &limit);
        int64_t key = replicas > 0 ? replicas << BITS | t->rank[row] : -1 - limit;
        found[row - begin] = t->passes[row] ? key : 0;
    }
}

/* Return the row with the highest key, or -1 if no pod fits. The resource that limits the best node
 * so far rules out nearly all other nodes without a division. */
int64_t best(const KernelTable *t, int64_t begin, int64_t end)
{
    int64_t most = 0, found = -1, rank = -1, limit;
    const int64_t *limiting = t->free;
    /* The amounts of that resource which a node needs to tie with the best one, and to beat it. */
    int64_t same = 1, more = 1;
    for (int64_t row = begin; row < end; row++) {
        if (limiting[row] < (t->rank[row] > rank ? same : more) || !t->passes[row])
            continue;
        int64_t replicas = count_fitting(t, t->free + row, t->nodes, &limit);
        if (replicas < 1 || replicas < most || (replicas == most && t->rank[row] < rank))
            continue;
        most = replicas, found = row, rank = t->rank[row];
        limiting = t->free + t->resources[limit] * t->nodes;
        same = replicas * t->amounts[limit];
        more = same > INT64_MAX - t->amounts[limit] ? INT64_MAX : same + t->amounts[limit];
    }
    return found;
}

/* Map a number of replicas to the common scale, exactly as MostReplicas.scale does. */
static int64_t scale(int64_t replicas)
{
    int64_t next = replicas < 1 << 20 ? replicas + 1 : 1 << 20;
    int64_t doublings = 63 - __builtin_clzll(next);
    return 50 * doublings + (50 * (next - ((int64_t)1 << doublings)) >> doublings);
}

/* Apply pending changes, and return the best row in the cluster with the highest score, or -1. The
 * last three parameters are the fields of Sum in sums.py. */
int64_t choose(const KernelTable *t, int64_t begin, int64_t end, const uint8_t *open,
               const int64_t *owed, const int64_t *points, int64_t most, _Bool scaled)
{
    int64_t highest = -1, cluster = -1;
    follow(t, begin, end);
    for (int64_t c = 0; c < t->clusters; c++) {
        int64_t replicas = t->rooms[c] - (owed ? owed[c] : 0);
        if (!open[c] || replicas <= 0)
            continue;
        int64_t score = points[c] + (scaled ? scale(replicas) : replicas < most ? replicas : most);
        if (score > highest) {
            highest = score;
            cluster = c;
        }
    }
    return cluster < 0 ? -1 : best(t, t->ranges[2 * cluster], t->ranges[2 * cluster + 1]);
}
