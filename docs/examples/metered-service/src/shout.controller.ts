import { Controller, Get, Headers, Param, UnauthorizedException } from '@nestjs/common';
import { Meter } from 'tidemark/client';

@Controller('shout')
export class ShoutController {
  constructor(private readonly meter: Meter) {}

  /** The header stands in for your own authentication. */
  @Get(':text')
  shout(@Param('text') text: string, @Headers('x-customer') customer?: string): { text: string } {
    if (!customer) throw new UnauthorizedException('the header X-Customer is missing');
    this.meter.record({ customer, characters: [...text].length });
    return { text: text.toUpperCase() };
  }
}
