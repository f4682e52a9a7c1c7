/**
 * A map that knows which key was used longest ago.
 *
 * The order of a `Map` would do that too, but V8 walks over deleted entries: in a large map, both moving one key to the end again
 * and again and finding the first key take time in proportion to its size.
 */

interface Place<Value> {
  key: string;
  value: Value;
  older?: Place<Value>;
  newer?: Place<Value>;
}

export class RecentlyUsed<Value> {
  private readonly places = new Map<string, Place<Value>>();
  private oldest?: Place<Value>;
  private newest?: Place<Value>;

  get size(): number {
    return this.places.size;
  }

  /** This is no use of the key. */
  get(key: string): Value | undefined {
    return this.places.get(key)?.value;
  }

  *values(): Iterable<Value> {
    for (const { value } of this.places.values()) yield value;
  }

  /** Of the keys that fit, the one that was used longest ago. */
  findOldest(fits: (key: string) => boolean): string | undefined {
    let place = this.oldest;
    while (place && !fits(place.key)) place = place.newer;
    return place?.key;
  }

  use(key: string, value: Value): void {
    const [former, place]: [Place<Value> | undefined, Place<Value>] = [this.places.get(key), { key, value }];
    if (former) this.unlink(former);
    place.older = this.newest;
    if (this.newest) this.newest.newer = place;
    this.newest = place;
    this.oldest ??= place;
    this.places.set(key, place);
  }

  delete(key: string): void {
    const place = this.places.get(key);
    if (place) this.unlink(place);
    this.places.delete(key);
  }

  clear(): void {
    this.places.clear();
    this.oldest = this.newest = undefined;
  }

  private unlink({ older, newer }: Place<Value>): void {
    if (older) older.newer = newer;
    else this.oldest = newer;
    if (newer) newer.older = older;
    else this.newest = older;
  }
}
