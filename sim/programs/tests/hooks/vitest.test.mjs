import * as vitest from "vitest";
import jars from "./jars.cjs";

jars.declare(vitest, vitest.vi.fn());
