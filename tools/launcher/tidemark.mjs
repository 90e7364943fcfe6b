#!/usr/bin/env node
import { launch } from './command.mjs';

void launch(false);
